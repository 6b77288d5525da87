class AccountsController < ActionController::Base
  def create
    account = Account.create!(name: params.require(:name))
    session[:account] = account.id
    cookies[:greeted] = "yes"
    redirect_to account_url(account)
  end

  def show
    render json: Account.find(params[:id])
  end

  # The bug: two deposits at once read the same balance.
  def deposit
    account = Account.find(session[:account])
    account.update!(balance: account.balance + params.require(:amount))
    render json: { balance: account.balance }
  end
end
